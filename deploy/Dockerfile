# An image with osp and your workflows. Build it in the root of the repository:
#   docker build -f deploy/Dockerfile -t runs .
FROM python:3.13-slim

COPY pyproject.toml README.md LICENSE /tmp/osprotocol/
COPY src /tmp/osprotocol/src
RUN pip install --no-cache-dir '/tmp/osprotocol[server,postgres,sso,notify,slack]' \
    && rm -r /tmp/osprotocol \
    && useradd --uid 10001 --user-group --create-home --home-dir /srv/runs runs

WORKDIR /srv/runs
# Replace this file with your own code, and install what it needs.
COPY deploy/workflows.py .

# A number, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
# For the SQLite file. A new volume takes the owner and mode of this folder.
RUN mkdir -m 700 .osp
VOLUME /srv/runs/.osp

ENV OSP_HOST=0.0.0.0
EXPOSE 8321
CMD ["osp", "serve", "workflows.py"]

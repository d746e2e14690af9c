# An image with osp and your workflows. Build it in the root of the repository:
#   docker build -f deploy/Dockerfile -t runs .
FROM python:3.15-slim

COPY pyproject.toml README.md LICENSE /tmp/osprotocol/
COPY src /tmp/osprotocol/src
RUN pip install --no-cache-dir '/tmp/osprotocol[server,postgres,sso,notify,slack]' \
    && rm -r /tmp/osprotocol \
    && useradd --uid 10001 --user-group --create-home --home-dir /srv/runs runs

# Debian makes a home private, but a platform may run the container under another uid, usually in the group 0.
# .osp is for the SQLite file. A new Docker volume takes the owner and mode of this folder.
RUN chmod 755 /srv/runs && install -d -m 770 -o 10001 -g 0 /srv/runs/.osp
VOLUME /srv/runs/.osp

WORKDIR /srv/runs
# Replace this file with your own code, and install what it needs.
COPY deploy/workflows.py .

# A number, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001

# Unless it is named, a database is rejected in a folder that is root's or open to all, as Kubernetes' volumes are.
ENV OSP_URL=/srv/runs/.osp/runs.db
ENV OSP_HOST=0.0.0.0
EXPOSE 8321
CMD ["osp", "serve", "workflows.py"]

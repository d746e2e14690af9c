# PostgreSQL, a server and two workers. docs/deploy.md has the commands.
name: osp

x-osp: &osp
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # For mail, single sign-on and your own settings. Those under `environment` take precedence.
  env_file:
    - path: .env
      required: false
  # Longer than OSP_GRACE plus 3 seconds.
  stop_grace_period: 30s
  depends_on:
    db:
      condition: service_healthy

x-environment: &environment
  OSP_URL: postgresql://osp@db/osp
  # Outside the URL, a password needs no escaping.
  PGPASSWORD: ${POSTGRES_PASSWORD:?choose a password for the database}
  OSP_GRACE: 25s

services:
  db:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_USER: osp
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?choose a password for the database}
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      # Over TCP: while the image creates the database, a temporary server answers on the socket.
      test: ["CMD", "pg_isready", "--host", "127.0.0.1", "--username", "osp"]
      interval: 2s
      retries: 30

  server:
    <<: *osp
    # With the workflows, so that it can start runs. It also executes them.
    command: ["osp", "serve", "workflows.py"]
    environment:
      <<: *environment
      OSP_PUBLIC_URL: ${OSP_PUBLIC_URL:-http://localhost:8321}
      # A proxy on this machine arrives from the gateway of one of Docker's default networks.
      OSP_PROXY_FROM: ${OSP_PROXY_FROM:-172.16.0.0/12,192.168.0.0/16}
    ports:
      # For a reverse proxy on this machine.
      - 127.0.0.1:8321:8321
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:8321/readyz')"]
      start_period: 30s

  worker:
    <<: *osp
    command: ["osp", "worker", "workflows.py"]
    environment:
      <<: *environment
      OSP_HEALTH: 127.0.0.1:8322
    deploy:
      replicas: 2
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:8322/healthz')"]
      start_period: 30s

volumes:
  db:

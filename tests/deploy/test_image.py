"""deploy/Dockerfile and the services of deploy/compose.yaml, as far as that goes without a container engine."""

import json
import os
import re
import shutil
import signal
import sys
from contextlib import ExitStack, contextmanager

import psycopg
import pytest
import yaml

from tests.deploy.image import Image, stop
from tests.deploy.programs import DEPLOY, ROOT, program, unavailable
from tests.postgres.server import Server, find_binaries, free_port

pytestmark = pytest.mark.image

PASSWORD = "p@ss/w:rd#1"
ADD_USER = ("osp", "user", "add", "ann", "--role", "admin", "--role", "operator", "--password-stdin")


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    if sys.platform != "linux" or os.geteuid() != 0:
        pytest.skip("executing the image's commands as its user needs Linux and root")
    program("setpriv", "util-linux")
    with Image(tmp_path_factory.mktemp("image")) as built:
        built.build(DEPLOY / "Dockerfile", ROOT, ROOT / "constraints.txt")
        yield built


@contextmanager
def running(image, command, variables):
    """A container that has started its work; it must end with success at SIGTERM."""
    container = image.start(*command, **variables)
    try:
        seen = []
        while "executing runs of publish" not in (line := container.stdout.readline()):
            assert line, "".join(seen)
            seen.append(line)
        yield
    except BaseException:
        container.kill()
        container.communicate()
        raise
    assert stop(container, signal.SIGTERM) == 0


def publish(image, variables):
    """Starts a run, approves it and waits for its result, with commands that execute nothing themselves."""
    start = image.run("osp", "run", "workflows.py:publish", "Tokyo", "--detach", "--json", **variables)
    script = (
        "import osprotocol, sys\n"
        "run = osprotocol.blocking().get(sys.argv[1])\n"
        "next(event for event in run.events() if event.type == 'request.opened')\n"
        "run.approve(by='bo')\n"
        "print(run.result())"
    )
    return image.run("python", "-c", script, json.loads(start)["id"], **variables).strip()


def test_the_container_keeps_runs_in_its_volume_as_its_own_user(image):
    image.run(*ADD_USER, stdin="correct horse battery staple\n")
    with running(image, image.command, {"OSP_PORT": "0"}):
        assert publish(image, {}) == "Ten things about Tokyo"
    assert image.path(".osp/runs.db").stat().st_uid == 10001


@pytest.fixture
def volume(image):
    """An empty folder with the owner and mode that the image has given it. The image's own returns after the test."""
    folder, kept = image.path(".osp"), image.path(".kept")
    built = folder.stat()
    shutil.move(folder, kept)
    folder.mkdir()
    os.chown(folder, built.st_uid, built.st_gid)
    folder.chmod(built.st_mode)
    yield folder
    shutil.rmtree(folder)
    shutil.move(kept, folder)


def apply_fs_group(volume, group):
    """Do what Kubernetes does to a volume before each start of a pod with `fsGroup`."""
    for path in (volume, *volume.iterdir()):
        os.chown(path, -1, group)
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))


def assert_starts_twice(image, before_start=lambda: None):
    """The second start needs the user that was added at the first, or it would not listen."""
    before_start()
    image.run(*ADD_USER, stdin="correct horse battery staple\n")
    before_start()
    with running(image, image.command, {"OSP_PORT": "0"}):
        assert publish(image, {}) == "Ten things about Tokyo"


@pytest.mark.parametrize("user", ["10001:10001", "54321:54321"])
def test_the_container_starts_twice_on_an_empty_dir(image, volume, monkeypatch, user):
    monkeypatch.setattr(image, "user", user)
    os.chown(volume, 0, 0)
    volume.chmod(0o777)
    assert_starts_twice(image)


@pytest.mark.parametrize("users", [("10001:2000", "10001:2000"), ("54321:2000", "54322:2000")], ids=["same", "changed"])
def test_the_container_starts_twice_on_a_volume_of_its_fs_group(image, volume, monkeypatch, users):
    os.chown(volume, 0, 0)
    volume.chmod(0o755)
    left = iter(users)

    def mount():
        monkeypatch.setattr(image, "user", next(left))
        apply_fs_group(volume, 2000)

    assert_starts_twice(image, mount)


def test_the_container_starts_twice_on_a_new_docker_volume_under_another_uid(image, volume, monkeypatch):
    monkeypatch.setattr(image, "user", "54321:0")
    assert_starts_twice(image)


def service(name, port_by_default):
    """The command, variables and health check of a service, with free ports for its own."""
    text = (DEPLOY / "compose.yaml").read_text()
    text = re.sub(r"\$\{POSTGRES_PASSWORD[^}]*\}", json.dumps(PASSWORD), text)
    text = re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", text)
    for default, port in port_by_default.items():
        text = text.replace(default, str(port))
    found = yaml.safe_load(text)["services"][name]
    return found["command"], found["environment"], found["healthcheck"]["test"][1:]


def test_the_services_of_the_compose_file_work_on_postgresql_and_are_healthy(image):
    if (binaries := find_binaries()) is None:
        unavailable("there is no PostgreSQL here")
    ports = {"8321": free_port(), "8322": free_port()}
    with image.path("/etc/hosts").open("a") as hosts:
        hosts.write("\n127.0.0.1 db\n")
    with Server(binaries) as database, ExitStack() as containers:
        with psycopg.connect(database.url, autocommit=True) as owner:
            owner.execute("CREATE DATABASE osp")
        local = {"PGPORT": str(database.port), "OSP_PORT": str(ports["8321"])}
        services = [service(name, ports) for name in ("server", "worker")]
        variables = services[0][1] | local
        image.run(*ADD_USER, stdin="correct horse battery staple\n", **variables)
        for command, environment, health_check in services:
            containers.enter_context(running(image, command, environment | local))
            image.run(*health_check)
        assert publish(image, variables) == "Ten things about Tokyo"

"""`manage.py demo`: prepares the database, and runs the web server and a worker until Ctrl-C."""

import signal
import subprocess
import sys

from claims.models import FINANCE
from django.conf import settings
from django.contrib.auth.models import Group, User
from django.core.management import BaseCommand, call_command


class Command(BaseCommand):
    help = "Create the tables and sample users, then start the web server and a worker."

    def add_arguments(self, parser):
        parser.add_argument("--port", type=int, default=8000)

    def handle(self, port, **options):
        call_command("migrate", verbosity=0)
        finance, _ = Group.objects.get_or_create(name=FINANCE)
        for name, groups in {"ann": [finance], "bob": [finance], "cy": []}.items():
            if not User.objects.filter(username=name).exists():
                User.objects.create_user(name, f"{name}@example.com", password=name).groups.set(groups)
        print(f"Open http://127.0.0.1:{port} and sign in as ann, bob or cy. The password is the name.", flush=True)

        for number in (signal.SIGTERM, getattr(signal, "SIGHUP", signal.SIGINT)):  # Windows has no SIGHUP
            signal.signal(number, signal.default_int_handler)
        manage = [sys.executable, settings.BASE_DIR / "manage.py"]
        commands = (["runserver", str(port), "--noreload"], ["osp", "worker", "--queue", "default,mail"])
        web, worker = (subprocess.Popen([*manage, *one], start_new_session=True) for one in commands)
        try:
            sys.exit(web.wait())
        except KeyboardInterrupt:
            pass
        finally:
            for process in (web, worker):
                process.terminate()
                process.wait()

"""Bugs under everything: commits, the disk, the journal, migrations, the ledger elsewhere."""

from __future__ import annotations

from tests.lab.bugs.shape import Bug, Cases, Node

_STORE, _TRANSACTION = "_sqlite/store.py", "_store/transaction.py"
_DATABASE = "_sqlite/database.py"

BUGS = (
    Bug(
        "acknowledged before it is committed",
        "a start or an approval was confirmed and is gone after a crash",
        _STORE,
        '            connection.execute("COMMIT")\n        except',
        '            if self.counters.commits % 2:\n                connection.execute("COMMIT")\n        except',
        Cases("named_points", 2),
        r"before the result of step \d+ was committed|was told|does not exist",
        hangs=True,
    ),
    Bug(
        "full does not wait for the disk",
        "a power cut takes back what was confirmed",
        _DATABASE,
        '{"full": "FULL", ',
        '{"full": "NORMAL", ',
        Cases("power_loss", 40),
        r"at full, .*(?:lost is what was told|had to last)",
    ),
    Bug(
        "at normal no decision waits for the disk",
        "a power cut takes back a person's approval",
        _STORE,
        '"full" if force_sync and self._durability == "normal" else',
        '"full" if force_sync and self._durability == "never" else',
        Cases("power_loss", 40),
        r"at normal, .*lost is what was told",
    ),
    Bug(
        "the folder of a new database is not synced",
        "a power cut takes the whole database, which was there and confirmed things",
        _DATABASE,
        "            system.sync_folder(folder.parent)\n",
        "",
        Cases("power_loss", 250),
        r"lost is what was told",
    ),
    Bug(
        "locks end when the files are read",
        "a step that archives its project folder has the log removed by the next command in another terminal",
        "_sqlite/locks.py",
        "        fcntl.fcntl(descriptor, _F_OFD_SETLK, ",
        "        fcntl.fcntl(descriptor, fcntl.F_SETLK, ",
        Node("tests/sqlite/test_locks.py::test_the_log_stays_when_another_process_ends_after_the_files_were_read_here"),
        r"was deleted or replaced",
    ),
    Bug(
        "a failed commit is not read back",
        "somebody is told that a start failed, and the run is there",
        _STORE,
        "            if not self._read_back(transaction):\n",
        "            self._read_back(None)\n            if transaction is None or error:\n",
        Node("tests/services/test_audit.py::test_a_commit_of_unknown_outcome_is_one_record"),
        r"StoreError: .* disk I/O error",
    ),
    Bug(
        "a failed commit counts as one",
        "a start was confirmed and is nowhere",
        _STORE,
        "            if not self._read_back(transaction):\n",
        "            if not self._read_back(transaction) and transaction is None:\n",
        Cases("io_faults", 90),
        r"was told as done, and the file does not have it",
    ),
    Bug(
        "the connection is not opened again",
        "after one failed commit nothing works until somebody starts the process again",
        _STORE,
        "        if self._write_connection is None:\n"
        "            self._write_connection = self._reconnect()\n"
        "        return self._write_connection",
        "        if self._write_connection is None:\n"
        '            raise StoreError(str(self.path), "is closed")\n'
        "        return self._write_connection",
        Cases("io_faults", 90),
        r"the disk is well, and readiness says",
    ),
    Bug(
        "checksums are not compared",
        "a run goes on with a result that the disk has changed",
        _TRANSACTION,
        "if checksum(run, columns) != stored_checksum or event.number != first + len(events):",
        "if event.number != first + len(events):",
        Cases("bit_rot", 40),
        r"went on although its journal is not as it was",
    ),
    Bug(
        "a restored backup just goes on",
        "what was under way when a backup was made happens again when it is restored: letters, payments",
        "_engine/worker/membership.py",
        'if await _query(self._store, self._writer, "find_setting", restore.BACKUP_SETTING):',
        'if not await _query(self._store, self._writer, "find_setting", restore.BACKUP_SETTING):',
        Node("tests/store/test_restore.py::test_what_may_have_gone_on_in_the_original_asks_first"),
        r"Right contains 3 more items",
    ),
    Bug(
        "the start's key is looked up outside of its commit",
        "a start that is sent twice at once fails, or makes two runs",
        "_engine/runs/start.py",
        "        return transaction.find_by_idempotency_key(*keyed)\n",
        "        return None\n",
        Node("tests/processes/test_terminal.py::test_two_processes_that_start_with_one_key_start_one_run"),
        r"UNIQUE constraint failed: runs.id",
    ),
    Bug(
        "another input under the same key is taken for the same",
        "a start with a key that was used is answered with the run of another input",
        "_engine/runs/start.py",
        "if digest == start.input_digest:",
        "if existing.workflow == start.workflow:",
        Cases("histories", 100),
        r"no order of these calls explains the answers",
    ),
    Bug(
        "the key of a request is not in the commit of its change",
        "a request that is sent again after a crash is done again",
        "_sqlite/transaction.py",
        "        if self._replies:\n",
        "        if self._replies and self._logs:\n",
        Node("tests/server/routes/test_idempotency.py::test_crash_between_commit_and_answer"),
        r"KeyError: 'idempotency-replayed'",
    ),
    Bug(
        "an audit record is missing",
        "nobody can tell who approved",
        _TRANSACTION,
        "self._audit.extend(self._staged_audit)",
        "pass",
        Node("tests/services/test_audit.py::test_what_a_signed_in_person_does_is_written_down"),
        r"\[entry\] = await services.audit_log.entries\(\)",
    ),
    Bug(
        "an audit record is outside of the commit",
        "somebody approved, and after a crash nobody can tell who",
        "_sqlite/transaction.py",
        "        if self._audit:\n",
        '        if self._audit:\n            self.connection.execute("COMMIT; BEGIN IMMEDIATE")\n',
        Node("tests/services/test_audit.py::test_a_commit_of_unknown_outcome_is_one_record"),
        r"\[\] == \['run.pause'\]",
    ),
    Bug(
        "a migration is no transaction",
        "a crash in an upgrade leaves a file that no version opens",
        _DATABASE,
        "                    connection.execute(MIGRATIONS[number])\n",
        '                    connection.execute("COMMIT")\n'
        "                    connection.execute(MIGRATIONS[number])\n"
        '                    connection.execute("BEGIN IMMEDIATE")\n',
        Cases("migrations", 10),
        r"neither of version 1 nor of today's|could work",
    ),
    Bug(
        "a newer file is opened",
        "an older version writes into a file that it does not understand",
        _DATABASE,
        "if version > SCHEMA_VERSION:",
        "if version > 1_000 * SCHEMA_VERSION:",
        Cases("migrations", 10),
        r"older code opened a newer file",
    ),
    Bug(
        "a name is put into SQL",
        "whoever may search runs can read every table",
        "_engine/views/filters.py",
        "        where.append(_OF_WORKFLOW)\n        values.append(filter.workflow)\n",
        "        where.append(f\"r.workflow = '{filter.workflow}'\")\n",
        Node("tests/server/security/test_attacks.py::test_published_payloads_reach_no_statement"),
        r"DROP TABLE canary",
    ),
    Bug(
        "a cursor is one too far",
        "the last run of each page is on no page",
        "_engine/views/paging.py",
        "next_cursor = str(listed[limit - 1].key) if len(listed) > limit else None",
        "next_cursor = str(listed[limit].key) if len(listed) > limit else None",
        Node(
            "tests/conformance/test_embedded.py"
            "::test_the_embedded_engine_keeps_the_sentence[a_new_run_does_not_shift_a_page-lingering]"
        ),
        r"At index 2 diff",
    ),
    Bug(
        "a reader is never closed",
        "the log of the database grows for as long as the server runs",
        "_sqlite/reader.py",
        'connection.execute("ROLLBACK")',
        "pass",
        Node("tests/engine/views/test_statistics.py::test_counting_keeps_no_commit_from_leaving_the_log"),
        r"busy == 0",
    ),
)

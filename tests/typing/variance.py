"""What holds a result of one type can stand for what holds a wider one."""

from osprotocol import BlockingExecution, Execution, Run, Step


def widen(run: Run[str], execution: Execution[str], blocking: BlockingExecution[str], step: Step[[int], str]) -> object:
    wide: tuple[Run[object], Execution[object], BlockingExecution[object], Step[[int], object]]
    wide = run, execution, blocking, step
    return wide

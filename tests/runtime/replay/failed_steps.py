"""Records of failed steps, for the histories from which a retry is planned."""

TERMINAL = '{"terminal":true}'


def failed(position, details='{"type":"ValueError"}'):
    return "step.failed", position, "ship", None, details

-- Schema version 26: converts rows of earlier releases. _store/old_interrupts.py is a part of it.

-- Workers of 0.1 stored no definitions, and the earliest only a list of names. Their code stands in for their version.
UPDATE workers SET workflows = (SELECT json_group_object(e.value, '') FROM json_each(workers.workflows) AS e)
WHERE workflows LIKE '[%' AND json_valid(workflows);
UPDATE workers SET accepts = (
  SELECT json_group_object(e.key, json_array(e.value, e.value, e.value)) FROM json_each(workers.workflows) AS e
) WHERE accepts IS NULL AND json_valid(workflows);

-- Nothing reads these: the incidents that an address knew up to 0.3.0, and which release a token's client had.
DELETE FROM settings WHERE name GLOB 'problems *' OR name GLOB 'client of token *';

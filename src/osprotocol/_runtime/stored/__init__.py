"""How the journal spells its facts. Rules read the fields of these types; only their codecs know the text."""

"""Writes the generated parts of the manual, and the types of the blocking client: `make docs`."""

from docgen.generate import write_all

if __name__ == "__main__":
    write_all()

"""The SQLAlchemy dialect. Only SQLAlchemy imports it, through the entry point of the wheel."""

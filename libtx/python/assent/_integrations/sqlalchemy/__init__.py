"""What stands behind `assent.sqlalchemy`."""

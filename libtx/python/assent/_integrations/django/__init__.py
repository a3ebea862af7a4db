"""What stands behind `assent.django`."""

"""Frameworks, queues and services. The public modules at the top lead here."""

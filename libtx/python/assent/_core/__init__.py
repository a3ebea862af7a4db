"""Clients, transactions and locks, above a backend."""

"""What sends commands to Redis: redis-py, Celery and RQ."""

"""Finds the writes after which django-cachalot would keep a stale row, if they commit after Django's block."""

from django.apps import apps


def list_written_tables(alias: str) -> list[str]:
    """Return the cached tables that the open block has written. Cachalot's signal comes only after the vote."""
    if not (apps.apps_ready and apps.is_installed("cachalot")):
        return []
    from cachalot.cache import cachalot_caches
    from cachalot.settings import cachalot_settings

    if not cachalot_settings.CACHALOT_ENABLED or alias not in cachalot_settings.CACHALOT_DATABASES:
        return []
    return sorted(getattr(cachalot_caches.get_cache(db_alias=alias), "to_be_invalidated", ()))

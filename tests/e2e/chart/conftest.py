def pytest_unconfigure(config):
    """Ends the output with the count that CI reads."""
    stats = config.pluginmanager.get_plugin("terminalreporter").stats
    failed = sum(len(stats.get(outcome, [])) for outcome in ("failed", "error", "skipped"))
    print(f"{len(stats.get('passed', []))} passed, {failed} failed")

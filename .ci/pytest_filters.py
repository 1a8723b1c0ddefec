"""A pytest plugin that refuses a word of `-k` or `-m` that matches no test.

pytest itself fails only if the whole selection is empty.
"""

import re

import pytest
from _pytest.mark import KeywordMatcher


def pytest_collection_modifyitems(session: pytest.Session, config: pytest.Config, items: list[pytest.Item]) -> None:
    """Sees all tests, because a plugin's hook runs before pytest deselects any."""
    if session.testsfailed:
        return  # A module that could not be imported is the better explanation.
    markers = {marker.name for item in items for marker in item.iter_markers()}
    keywords = [KeywordMatcher.from_item(item) for item in items]
    unmatched = [f"-m {word}" for word in words(config.option.markexpr) if word not in markers]
    unmatched += [f"-k {word}" for word in words(config.option.keyword) if not any(matches(word) for matches in keywords)]
    for word in unmatched:
        # Unlike an exception, a report also reaches the user from a worker of xdist.
        config.hook.pytest_collectreport(report=pytest.CollectReport("", "failed", f"{word} matches no test", []))


def words(expression: str) -> list[str]:
    return [word for word in re.findall(r"[^\s()]+", expression) if word not in ("and", "or", "not")]

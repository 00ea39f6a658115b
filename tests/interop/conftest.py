"""Fixtures for the tests of the web page."""

import pytest


@pytest.fixture
def clean_console(t, page):
    yield
    t.eq(page.errors(), [], "errors in the console")

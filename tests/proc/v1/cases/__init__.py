"""The cases of test_api.py: each function test_NAME of these modules, in order."""

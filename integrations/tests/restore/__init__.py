"""The parts of test_restore_histories.py."""

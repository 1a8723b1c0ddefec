"""The parts of test_restore_histories.py and test_backup_histories.py."""

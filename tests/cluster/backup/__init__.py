"""Taking, archiving, copying and reading backups."""

"""Members that join, leave, crash, pause and catch up."""

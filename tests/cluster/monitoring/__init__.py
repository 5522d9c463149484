"""What operators see: metrics, alerts, logs, traces, doctor and the console."""

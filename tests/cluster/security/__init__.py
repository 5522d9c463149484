"""TLS, certificates, authentication, permissions and the audit log."""

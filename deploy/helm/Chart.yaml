apiVersion: v2
name: kvd
description: A kvd cluster with mutual TLS, authentication and backups
version: 0.2.0
appVersion: "0.10.0"

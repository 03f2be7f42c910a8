apiVersion: v2
name: secrets
version: 1.0.0

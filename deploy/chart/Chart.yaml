apiVersion: v2
name: twgd
description: Archives streams in a durable raw store and loads them into Parquet and Postgres
type: application
# As in cmd/twgd/app/VERSION. Between releases, "make dist" adds the commit.
version: 0.7.0-dev
appVersion: 0.7.0-dev
kubeVersion: ">=1.27.0-0"

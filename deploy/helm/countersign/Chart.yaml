apiVersion: v2
name: countersign
description: Approval gate for privileged APIs, on your own Postgres
version: 1.1.0
kubeVersion: ">=1.30.0-0" # for the preStop sleep, and for sidecars

apiVersion: v2
name: assent
description: Atomic commits across PostgreSQL, MariaDB and MySQL, with a replicated log of decisions
type: application
version: 0.13.0
appVersion: "0.13.0"
kubeVersion: ">=1.28.0-0" # a coordinator takes its number from the label apps.kubernetes.io/pod-index

apiVersion: v2
name: concordat
description: A confidential consortium ledger, one pod for each node
type: application
version: 0.6.0-dev
appVersion: "0.6.0-dev"
kubeVersion: ">=1.29.0-0"

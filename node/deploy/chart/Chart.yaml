apiVersion: v2
name: concordat
description: A confidential consortium ledger, one pod for each node
type: application
version: 0.2.0
appVersion: "0.1.0"
kubeVersion: ">=1.29.0-0"

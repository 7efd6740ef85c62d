apiVersion: v2
name: concordat
description: One organisation's node, follower and backup in a confidential consortium ledger
type: application
version: 0.8.0-dev
appVersion: "0.8.0-dev"
kubeVersion: ">=1.29.0-0"

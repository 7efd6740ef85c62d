apiVersion: v2
name: concordat
description: One organisation's node, follower and backup in a confidential consortium ledger
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.29.0-0"

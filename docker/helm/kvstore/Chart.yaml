apiVersion: v2
name: kvstore
description: A replicated, sharded key-value store with linearizable reads and writes
type: application
version: 0.7.0
appVersion: "0.7.0"
# For nodeTaintsPolicy in the topology spread constraints.
kubeVersion: ">=1.26.0-0"

apiVersion: v2
name: conclave
description: A replicated secrets store, compatible with the AWS Secrets Manager API
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.27.0-0"
keywords: [secrets, kms, raft]

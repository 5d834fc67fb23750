apiVersion: v2
name: flashsale
description: A replicated server that sells limited stock to a crowd
type: application
# deploy/helm/generate copies both versions from Cargo.toml.
version: 0.8.0
appVersion: 0.8.0
# A pod reads its ordinal from a label that older versions do not set.
kubeVersion: ">=1.28.0-0"

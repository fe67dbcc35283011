apiVersion: v2
name: quorate
description: A replicated key/value store that executes every command exactly once
version: 0.11.0
appVersion: 0.11.0
kubeVersion: '>=1.25.0-0'

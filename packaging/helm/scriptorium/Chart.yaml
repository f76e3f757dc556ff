apiVersion: v2
name: scriptorium
description: A replicated log, with scribes that keep it and workers that run the state machine
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.23.0-0"

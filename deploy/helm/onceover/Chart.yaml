apiVersion: v2
name: onceover
description: A mirror between Kafka clusters that puts every record on the target exactly once.
type: application
version: 0.13.0
appVersion: "0.13.0"
kubeVersion: ">=1.27.0-0"

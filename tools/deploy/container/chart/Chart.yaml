apiVersion: v2
name: pando
description: A coordination service for the clients of ZooKeeper, etcd and Consul
version: 0.14.0
# A pod learns its index from a label that came with this release.
kubeVersion: ">=1.28.0-0"

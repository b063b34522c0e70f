apiVersion: v2
name: crds
description: The CRDs of Roompin's controller
version: 0.0.0

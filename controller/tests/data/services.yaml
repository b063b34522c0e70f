apiVersion: apps.jit.si/v1alpha1
kind: Jitsi
metadata: {name: meet, namespace: jitsi}
spec:
  domain: meet.example.org
  metrics: true
  whiteboard:
    enabled: true
    env: [{name: USER_LIMIT, value: "50"}]
  etherpad: {enabled: true, claimName: pads, names: random}
  subtitles:
    enabled: true
    secretName: speech
    resources: {requests: {cpu: 500m}}

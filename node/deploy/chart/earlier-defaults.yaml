# The defaults of the values that only releases without `organisation` use: see "Releases of 0.5.0
# and earlier" in docs/spec/chart.md. No default here may be true, since it would replace a false.
replicas: 3
existingFolder: false
service: {certificate: ""}
founding: {constitution: "", recoveryThreshold: 1, certificateDays: 90, members: {}}
operator: {secret: ""}
spread: {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
external: {domain: "", type: LoadBalancer, publish: false}

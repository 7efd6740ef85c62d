// Package datacentre gives a founded service the everyday faults of its machines: slow name
// servers, low limits, jobs that clean up, new disks, new packages, and a backup's lost mount. It
// runs in a network namespace of its own, and needs root. `make robustness` runs it.
package datacentre

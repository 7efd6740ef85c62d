// Package kubernetes runs the lines of docs/KUBERNETES.md under a real kubelet. `make kubernetes`
// installs the cluster's programs and runs it.
//
// The test program builds the images, and then starts itself again through the script cluster, in
// the namespaces of a new cluster. One cluster with one worker stands for those of all
// organisations, each of which gets a namespace.
package kubernetes

// Package podaddr keeps a node without a pod network from connecting to the addresses of pods and services.
package podaddr

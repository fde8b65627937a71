// Package daemonerr classifies the errors of requests to containerd.
package daemonerr

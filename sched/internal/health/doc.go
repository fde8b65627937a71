// Package health derives problems for the cluster's overview. Its functions are pure.
package health

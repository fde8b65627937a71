// Package regions derives what servers, nodes and health checks share about paired regions. Its functions are pure.
package regions

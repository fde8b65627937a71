// Package csileader makes the leader's calls to the controllers of CSI plugins. Package volumes/csi/csiplan decides
// which calls are due. This package runs them, retries them with backoff and commits their results. It keeps only the
// delays in memory, so a new leader continues from the rows.
package csileader

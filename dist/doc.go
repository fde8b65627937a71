// Package dist contains the files that are distributed with the binary: the systemd units, example configurations, the
// installer, Prometheus alerts and a Grafana dashboard. It also has the version, and the scripts that build a release.
//
// It must not import any other package of this module.
package dist

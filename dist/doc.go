// Package dist contains the files that are distributed with the binary: the systemd units, example configurations, the
// Debian packaging (package.sh), Prometheus alerts and a Grafana dashboard.
//
// It must not import any other package of this module.
package dist

// Package peers tests Drover with the real programs that it replaces or works with, such as Nomad's command line,
// Traefik and Prometheus. Run it with `make test-peers`; without $PEERS_BIN, it runs no test.
//
// To add a program, list its conda-forge package in dist/peers.sh and write a test that calls newCluster and program.
// Everything runs in the testbed's network namespaces, which have no route to other hosts.
package peers

// Command make runs a released binary, named by its commit, to write the test data of package released. It requires
// root.
package main

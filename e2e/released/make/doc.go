// Command make has the binary of a release, named by its commit, write the data of package released. It needs root.
package main

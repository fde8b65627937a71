// Command testrun runs a part of the test suite from the repository root, and displays the results with gotestsum.
//
//	testrun first             go test -short, then one real cluster
//	testrun rest              what the last run of the first tier skipped as slow
//	testrun full              all tests
//	testrun race PACKAGE...   all tests of the packages, with the race detector where they allow it
//
// Unless CI is true, the first tier reuses the results of unchanged packages that start no other program.
//
// It lists every skipped test with its reason, and counts the slow ones. It exits with 1 unless every `go test` exits
// with 0, every test that it selected by name runs, and at least one test passes.
package main

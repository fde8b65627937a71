// Command testrun runs a tier of the test suite from the repository root, and displays the results with gotestsum.
//
//	testrun first   go test -short, then one real cluster
//	testrun rest    the tests that the last successful run of the first tier left out
//	testrun full    all tests
//
// Unless CI is true, the first tier reuses the results of unchanged packages that start no other program.
//
// It lists every skipped test with its reason, and counts the slow ones. It exits with 1 unless every `go test` exits
// with 0, every test that it selected by name runs, and at least one test passes.
package main

// Command testreport summarizes files of `go test -json` output. It prints the packages that ran, the output of failed
// tests, and every skipped test with its reason. It exits with 1 if a test failed or no test ran.
package main

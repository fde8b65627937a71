// Package tier sorts tests into two tiers. The first is `go test -short`, which `make test` runs. `make test-full` runs
// both.
//
// Tests use this package instead of testing.Short, so that CI can run exactly what the first tier left out.
package tier

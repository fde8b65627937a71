// Package job implements the `drover job`, `drover deployment` and `drover ps` commands, and monitors rollouts
// for other commands that change jobs.
package job

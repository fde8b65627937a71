// Package job implements `drover job`, `drover deploy`, `drover deployment` and `drover ps`. It also monitors rollouts
// for other commands that change jobs, and prints problems for `drover health` and `drover why`.
package job

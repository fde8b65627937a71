// Package affected finds the jobs that each problem of an overview affects, and gives the problem its title. Every
// client that explains a job shows these problems, so they all agree with `drover health`. Its functions are pure.
package affected

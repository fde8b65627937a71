// Command cli runs the stories in testdata. A story is a transcript of shell commands and their expected output, which
// is run against a real cluster of three servers and two workers. The program fails if the output differs.
// `-rewrite` accepts the current output, and `-story NAME` runs only the named stories.
//
// A story belongs here only if it needs a shell, real tasks or several nodes. The others are in cmd/drover/testdata,
// and TestEveryCommandIsCovered in cmd/drover checks that both sets together cover every command.
//
// The shell runs in testdata, with drover first in its PATH. In addition to the syntax of package story, these lines
// are supported:
//
//	= web 2 running    waits until two allocations of the job web have that client status
//	= until COMMAND    waits until a shell command succeeds
//
// The shell has these variables: $M1 … $M5 are the addresses of the agents (DROVER_ADDR is $M1), $N1 … $N5 their node
// IDs, $M1IP and $HOSTIP the IP addresses of the first node and of the shell, $HELLO the path of examples/hello, and
// $TMP a temporary directory for the story. It has these functions:
//
//	alloc NAME                 prints the ID of the newest allocation of that name, such as web.g[0]
//	by N                       sorts a table by its N-th column, below the header
//	image REF FILE [VERSION]   writes an image of hello like `docker save`; each version has its own digest
//	get URL                    prints the response of a web server
//	serve ADDRESS DIR &        serves the files of a directory over HTTP
//
// The cluster is secure, and the shell has its CA certificate and a management token (DROVER_TOKEN). A story whose
// first line contains "Open cluster." gets an open cluster instead.
//
// A story whose first line ends in "Needs root." is skipped without root. After each story, all jobs and imported
// images are removed.
package main

// Observer is the program in the containers of TestKubernetes and TestDockerSequences. It connects to the test, so that
// the test learns of every start and exit, and can query the container, without relying on the platform under test.
//
//	observer once NAME          reports its start and exits
//	observer serve NAME [PORT]  also answers queries, and responds to HTTP requests with its name
//	observer listen NAME        only responds to HTTP requests, for a container that cannot reach the test
//	observer ask QUERY...       prints the answer to a query
//
// The NAME "hostname" stands for the host name. These are the queries:
//
//	env               the variables whose names start with APP_
//	files DIR         the owner, mode and content of each file
//	dns TYPE NAME     the A, CNAME, SRV or PTR records
//	get URL [HOST]    the distinct responses to several requests
//	reach PORT NAME…  a line with the distinct responses for each name that exists and accepts connections
//	addresses         the container's IPv4 addresses, except those of its loopback
//	connect ADDR…     those of the addresses that accept a TCP connection
//	sh SCRIPT         the output of a script, which must succeed
//	absent QUERY      succeeds only if a name does not exist, a connection is refused, or the status is 404
package main

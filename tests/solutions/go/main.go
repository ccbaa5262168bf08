package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
)

var (
	servers   = map[string]*exec.Cmd{}
	addresses = map[string]string{}
	links     = map[[2]string]bool{}
	seen      = map[[2]string]string{}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func serve(address string) {
	listener, store := must(net.Listen("tcp", address)), map[string]string{}
	fmt.Println()
	for {
		connection := must(listener.Accept())
		write := must(bufio.NewReader(connection).ReadString('\n'))
		if key, _, found := strings.Cut(write, " "); found && write > store[key] {
			store[key] = write
		}
		for _, write := range store {
			io.WriteString(connection, write)
		}
		connection.Close()
	}
}

func ask(server, write string) map[string]string {
	connection, store := must(net.Dial("tcp", addresses[server])), map[string]string{}
	defer connection.Close()
	fmt.Fprintln(connection, write)
	for lines := bufio.NewScanner(connection); lines.Scan(); {
		store[strings.Fields(lines.Text())[0]] = lines.Text()
	}
	return store
}

func link(a, b string, up bool) {
	links[[2]string{a, b}], links[[2]string{b, a}] = up, up
}

func neighbours(node string) (found []string) {
	for server := range servers {
		if links[[2]string{node, server}] {
			found = append(found, server)
		}
	}
	return
}

func kill(server string) {
	servers[server].Process.Kill()
	servers[server].Wait()
	delete(servers, server)
}

func stabilize() {
	for range servers {
		for server := range servers {
			for _, other := range neighbours(server) {
				own := ask(server, "")
				for key, write := range ask(other, "") {
					if write > own[key] {
						ask(server, write)
					}
				}
			}
		}
	}
}

func get(client, key string) string {
	write := ""
	for _, server := range neighbours(client) {
		if found := ask(server, "")[key]; found > write {
			write = found
		}
	}
	if write < seen[[2]string{client, key}] {
		return "ERR_DEP"
	} else if write == "" {
		return "ERR_KEY"
	}
	seen[[2]string{client, key}] = write
	return strings.Fields(write)[2]
}

func main() {
	if len(os.Args) > 1 {
		serve(os.Args[1])
	}
	for stamp, lines := 0, bufio.NewScanner(os.Stdin); lines.Scan(); stamp++ {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "joinServer":
			for other := range servers {
				link(words[1], other, true)
			}
			if addresses[words[1]] == "" {
				addresses[words[1]] = fmt.Sprint("127.0.0.1:", 21200+len(addresses))
			}
			process := exec.Command(os.Args[0], addresses[words[1]])
			ready := must(process.StdoutPipe())
			process.Start()
			must(ready.Read(make([]byte, 1)))
			servers[words[1]] = process
		case "killServer":
			kill(words[1])
		case "joinClient", "createConnection", "breakConnection":
			link(words[1], words[2], words[0] != "breakConnection")
		case "stabilize":
			stabilize()
		case "printStore":
			for key, write := range ask(words[1], "") {
				fmt.Println(key + ":" + strings.Fields(write)[2])
			}
		case "put":
			write := fmt.Sprintf("%s %09d %s", words[2], stamp, words[3])
			seen[[2]string{words[1], words[2]}] = write
			ask(neighbours(words[1])[0], write)
		case "get":
			fmt.Println(words[2] + ":" + get(words[1], words[2]))
		}
	}
	for server := range servers {
		kill(server)
	}
}

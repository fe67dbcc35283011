// The driver of the benchmark `workloads`, on etcd's own Go client. Its arguments are the members'
// URLs, and with TLS a certificate. It answers the lines "prepare ROW" and "run" with one of JSON.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"strings"
	"time"

	v3 "go.etcd.io/etcd/clientv3"
)

func main() {
	if len(os.Args) > 2 {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	}
	for i, c := range conns(len(urls)) {
		for _, err := c.Put(ctx, "up", ""); err != nil; _, err = c.Put(ctx, "up", "") {
			time.Sleep(100 * time.Millisecond)
		}
		if s := must(c.Status(ctx, urls[i])); s.Leader == s.Header.MemberId {
			urls[0], urls[i] = urls[i], urls[0]
		}
	}
	if c := opened[0]; config.TLS != nil {
		for _, name := range []string{"root", "app"} {
			must(c.UserAdd(ctx, name, "benchmark"))
			must(c.RoleAdd(ctx, name))
			must(c.UserGrantRole(ctx, name, name))
		}
		must(c.RoleGrantPermission(ctx, "app", "a", "z", v3.PermissionType(v3.PermReadWrite)))
		must(c.AuthEnable(ctx))
		time.Sleep(500 * time.Millisecond)
		config.Username, config.Password = "app", "benchmark"
	}
	out := json.NewEncoder(os.Stdout)
	out.Encode(map[string]string{"leader": urls[0]})
	var prepared run
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		verb, name, _ := strings.Cut(in.Text(), " ")
		if verb == "run" {
			out.Encode(prepared())
			continue
		}
		prepared = prepare(name)
		out.Encode(result{})
	}
}

// A row whose name ends in "-warm" first runs five times, so that V8 has optimised its code.
func prepare(name string) run {
	row := strings.TrimSuffix(name, "-warm")
	if row != name && !filled[name] {
		filled[name] = true
		for n := 0; n < 5; n++ {
			prepare(row)()
		}
	}
	for _, c := range opened {
		c.Close()
	}
	opened = nil
	return rows[row]()
}

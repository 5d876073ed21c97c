package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"

	"countersign/internal/testtools/harness"
)

// plainProxyEnv makes this program a plain reverse proxy. Its value is the upstream's URL.
const plainProxyEnv = "BENCH_PLAIN_PROXY"

// runPlainProxyIfAsked serves httputil.ReverseProxy on the inherited listener, if plainProxyEnv is set. It then never returns.
func runPlainProxyIfAsked() {
	target := os.Getenv(plainProxyEnv)
	if target == "" {
		return
	}
	upstream, err := url.Parse(target)
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		log.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(upstream)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: proxyConns}
	log.Fatal(http.Serve(listener, proxy))
}

// startPlainProxy starts the plain proxy as a separate process, like the service. It runs until ctx ends.
func (b *bench) startPlainProxy(ctx context.Context) (_ *exec.Cmd, addr string, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, "", err
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, "", err
	}
	defer listener.Close()
	file, err := listener.File()
	if err != nil {
		return nil, "", err
	}
	defer file.Close()
	cmd := exec.CommandContext(ctx, self)
	cmd.Env, cmd.ExtraFiles, cmd.Stderr = append(os.Environ(), plainProxyEnv+"="+b.peers.upstream), []*os.File{file}, os.Stderr
	return cmd, listener.Addr().String(), cmd.Start()
}

// measurePlainProxy measures a proxy without authentication, rules or audit.
func (b *bench) measurePlainProxy(ctx context.Context, base proxyBaseline) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd, addr, err := b.startPlainProxy(ctx)
	if err != nil {
		return err
	}
	defer func() { stop(); _ = cmd.Wait() }()
	target := newGetTarget(addr, "/v1/plain/42", "none")
	many, err := b.gets(ctx, target, proxyConns)
	if err != nil {
		return err
	}
	one, err := b.briefly().gets(ctx, target, 1)
	if err != nil {
		return err
	}
	printRatio(b.out, "proxy_plain_rate", many.rate/base.rate, fmt.Sprintf("%s, peak memory %.0f MiB", many.describe(), harness.PeakResidentMiB(cmd.Process.Pid)))
	printRatio(b.out, "proxy_plain_added_latency", ms(base.added(one))/ms(base.latency), fmt.Sprintf("%.2f ms", ms(base.added(one))))
	return nil
}

"""caller_adapter.py LIBRARY: the caller of ../calls/README.md, with one of the hooks."""

import asyncio
import contextlib
import functools
import json
import sys
import urllib.parse

import assent.grpc
import assent.httpx
import assent.requests
import grpc
import httpx
from drivers import DRIVERS, done, entered
from rules_adapter import Plain, Program, finish, serve

PATIENCE_S = 50


class Requests:
    def __init__(self, services, is_async):
        self.client = assent.requests.Session(services)
        self.client.trust_env = False

    async def send(self, service, method, url, reads):
        with self.client.request(method, url, stream=not reads, timeout=PATIENCE_S) as response:
            return response.status_code


class Httpx:
    def __init__(self, services, is_async):
        kind, hook = ((httpx.AsyncClient, assent.httpx.AsyncTransport) if is_async else
                      (httpx.Client, assent.httpx.Transport))
        self.client = kind(transport=hook(services), follow_redirects=True, timeout=PATIENCE_S)

    async def send(self, service, method, url, reads):
        if reads:
            return (await done(self.client.request(method, url))).status_code
        async with entered(self.client.stream(method, url)) as response:
            return response.status_code


class Grpc:
    def __init__(self, services, is_async):
        self.services, self.is_async = services, is_async

    @contextlib.asynccontextmanager
    async def connect(self, service):
        address = urllib.parse.urlsplit(self.services[service]).netloc
        if self.is_async:
            interceptors = assent.grpc.make_async_call_interceptors(service)
            async with grpc.aio.insecure_channel(address, interceptors=interceptors) as channel:
                yield channel
        else:
            with grpc.insecure_channel(address) as channel:
                yield grpc.intercept_channel(channel, assent.grpc.CallInterceptor(service))

    async def send(self, service, method, url, reads):
        async with self.connect(service) as channel:
            await done(channel.unary_unary("/check.Service/Run")(b"", timeout=PATIENCE_S))
        return 200


class Caller(Program):
    def __init__(self, library, *arguments):
        super().__init__(*arguments)
        self.library = library

    async def do_request(self, service, method, url, reads=True):
        self.seen.append(str(await self.library.send(service, method, url, reads)))

    async def do_peek(self, service, method, url):
        await self.do_request(service, method, url, reads=False)


def main(name):
    settings, is_async = json.loads(input()), name.endswith("_async")
    kind = {"requests": Requests, "httpx": Httpx, "grpc": Grpc}[name.removesuffix("_async")]
    make_program = functools.partial(Caller, kind(settings["services"], is_async))
    databases = Plain(DRIVERS["psycopg_async" if is_async else "psycopg"], settings["ports"])
    (asyncio.run if is_async else finish)(serve(settings, databases, make_program))


if __name__ == "__main__":
    main(sys.argv[1])

"""service_adapter.py SERVER: serves the checks of ../calls/README.md behind one kind of middleware."""

import asyncio
import concurrent.futures
import contextlib
import json
import logging
import socket
import sys
import threading

import assent
from drivers import DRIVERS, done
from rules_adapter import Plain, Program, finish


class Handled(Exception):
    pass


class Handler(Program):
    """`missing` is the framework's error for 404."""

    def __init__(self, service, request_headers, missing=None):
        super().__init__(service.client, service.databases)
        self.request_headers, self.missing = request_headers, missing
        self.status, self.headers, self.body, self.is_in_pieces = 200, {}, "", False

    async def do_status(self, status):
        self.status = status

    async def do_header(self, name, value):
        self.headers[name] = value

    async def do_echo(self, name):
        self.body = self.request_headers.get(name.lower(), "none")

    async def do_handled(self):
        raise Handled

    async def do_missing(self):
        raise self.missing

    async def do_pieces(self):
        self.body, self.is_in_pieces = "done", True


class Engines:
    """SQLAlchemy as a service uses it, without any block of Assent."""

    def __init__(self, ports):
        import sqlalchemy
        [(resource, port)] = ports.items()
        self.engine = sqlalchemy.create_engine(f"postgresql+psycopg2://app@127.0.0.1:{port}/bank")
        self.by_resource = {resource: self.engine}

    @contextlib.asynccontextmanager
    async def transaction(self, client, context):
        with self.engine.begin() as connection:
            yield connection

    async def execute(self, connection, resource, text, is_query):
        result = connection.exec_driver_sql(text)
        return result.scalar() if is_query else None


class MariadbEngines(Engines):
    def __init__(self, ports, is_async):
        from sqlalchemy import create_engine
        from sqlalchemy.ext.asyncio import create_async_engine
        [(resource, port)] = ports.items()
        url = f"mysql+{'aiomysql' if is_async else 'pymysql'}://app@127.0.0.1:{port}/bank"
        self.engine = (create_async_engine if is_async else create_engine)(url, pool_size=2, max_overflow=0)
        self.by_resource = {resource: self.engine}


class AsyncEngines(MariadbEngines):
    def transaction(self, client, context):
        return self.engine.begin()

    async def execute(self, connection, resource, text, is_query):
        await connection.exec_driver_sql(text)


def start_thread(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def serve_asgi(app):
    import uvicorn
    listener = socket.create_server(("127.0.0.1", 0))
    start_thread(uvicorn.Server(uvicorn.Config(app, log_level="critical", lifespan="off")).run, [listener])
    return listener.getsockname()[1]


def serve_wsgi(app):
    """One thread serves all requests."""
    from wsgiref import simple_server

    class Quiet(simple_server.WSGIRequestHandler):
        def log_message(self, *arguments):
            pass

    start_thread((server := simple_server.make_server("127.0.0.1", 0, app, handler_class=Quiet)).serve_forever)
    return server.server_port


class Service:
    """A synchronous one uses SQLAlchemy. An asynchronous one uses asyncpg in `client.transaction()`."""

    def __init__(self, ports, is_async):
        self.client = assent.AsyncClient() if is_async else assent.Client()
        self.open_databases(ports, is_async)

    def open_databases(self, ports, is_async):
        self.databases = Plain(DRIVERS["asyncpg"], ports) if is_async else Engines(ports)
        self.options = {} if is_async else {"engines": self.databases.by_resource}
        self.facts = {"has_savepoints": not is_async}


class FastAPI(Service):
    def __init__(self, ports, is_async):
        import fastapi
        from assent.asgi import JoinMiddleware
        from fastapi.middleware.gzip import GZipMiddleware
        super().__init__(ports, is_async)

        async def run_async(request: fastapi.Request, steps: str):
            await (handler := Handler(self, request.headers, fastapi.HTTPException(404))).run(json.loads(steps))
            return fastapi.Response(handler.body, handler.status, handler.headers)

        def run(request: fastapi.Request, steps: str):
            return finish(run_async(request, steps))

        app = fastapi.FastAPI(exception_handlers={Handled: lambda request, error: fastapi.Response()})
        app.add_api_route("/run", run_async if is_async else run, methods=["GET", "HEAD", "POST"])
        app.middleware("http")(lambda request, call_next: call_next(request))
        app.add_middleware(GZipMiddleware, minimum_size=1)
        app.add_middleware(JoinMiddleware, client=self.client, **self.options)
        self.facts["port"] = serve_asgi(app)


class Keeper(FastAPI):
    def open_databases(self, ports, is_async):
        self.databases = (AsyncEngines if is_async else MariadbEngines)(ports, is_async)
        self.options = {"engines": self.databases.by_resource}
        # The request is the handler's savepoint. Unlike asyncio.run(), this program's exit awaits no task.
        self.facts = {"own_requests": 1, "leaves_its_loop": is_async}


def handle_errors(get_response):
    """A middleware for Django."""
    from django.http import HttpResponse

    def middleware(request):
        return get_response(request)

    middleware.process_exception = lambda request, error: HttpResponse() if isinstance(error, Handled) else None
    return middleware


class Django:
    def __init__(self, ports, is_async):
        import django.conf
        [(resource, port)] = ports.items()
        django.conf.settings.configure(
            ROOT_URLCONF=self, ALLOWED_HOSTS=["*"], SECRET_KEY="none",
            MIDDLEWARE=["assent.django.JoinMiddleware", "__main__.handle_errors"],
            DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": port,
                                   "USER": "app", "NAME": "bank", "ASSENT_RESOURCE": resource}})
        from assent.django import get_client
        from django.core.asgi import get_asgi_application
        from django.core.wsgi import get_wsgi_application
        from django.urls import path
        self.client, self.databases, self.urlpatterns = get_client(), self, [path("run", self.view)]
        self.facts = {"has_savepoints": True, "port": serve_asgi(get_asgi_application()) if is_async
                      else serve_wsgi(get_wsgi_application())}

    def view(self, request):
        from django.http import Http404, HttpResponse, StreamingHttpResponse
        finish((handler := Handler(self, request.headers, Http404())).run(json.loads(request.GET["steps"])))
        kind = StreamingHttpResponse if handler.is_in_pieces else HttpResponse
        return kind(handler.body, status=handler.status, headers=handler.headers)

    @contextlib.asynccontextmanager
    async def transaction(self, client, context):
        from django.db import connection, transaction
        with transaction.atomic():
            yield connection

    async def execute(self, connection, resource, text, is_query):
        with connection.cursor() as cursor:
            cursor.execute(text)
            return cursor.fetchone()[0] if is_query else None


class Grpc(Service):
    def __init__(self, ports, is_async):
        import grpc
        from assent.grpc import AsyncJoinInterceptor, JoinInterceptor
        super().__init__(ports, is_async)

        async def run_async(message, context):
            handler = Handler(self, dict(list(context.invocation_metadata())))
            await handler.run(json.loads(message[message.index(b"[", 2):]))
            context.set_trailing_metadata([(name.lower(), value) for name, value in handler.headers.items()])
            return b"\n%c%s" % (len(handler.body), handler.body.encode())

        async def start():
            self.server = (grpc.aio.server(interceptors=[AsyncJoinInterceptor(self.client)]) if is_async else
                           grpc.server(concurrent.futures.ThreadPoolExecutor(1),
                                       interceptors=[JoinInterceptor(self.client, **self.options)]))
            self.server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("check.Service", {
                "Run": grpc.unary_unary_rpc_method_handler(run_async if is_async else
                                                           lambda *call: finish(run_async(*call)))})])
            self.facts["port"] = self.server.add_insecure_port("127.0.0.1:0")
            await done(self.server.start())

        start_thread((loop := asyncio.new_event_loop()).run_forever)
        asyncio.run_coroutine_threadsafe(start(), loop).result()


SERVERS = {"fastapi": (FastAPI, False), "fastapi_async": (FastAPI, True), "django_wsgi": (Django, False),
           "django_asgi": (Django, True), "grpc_server": (Grpc, False), "grpc_server_async": (Grpc, True),
           "kept": (Keeper, False), "kept_async": (Keeper, True)}


def main(name):
    logging.disable()  # The servers would log each handler's failure.
    kind, is_async = SERVERS[name]
    ports = {resource: port for resource, port in json.loads(input())["ports"].items() if resource != "jobs"}
    print(json.dumps((service := kind(ports, is_async)).facts), flush=True)
    for _ in sys.stdin:  # The only program is [["close"]].
        asyncio.run(done(service.client.close()))
        print("{}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1])

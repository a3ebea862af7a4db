"""Diverts a pipeline of redis-py into a transaction."""

import functools
import inspect
from typing import TYPE_CHECKING, Any, NoReturn

from ..._core.outbox import Command
from ...errors import UsageError
from .rq import guard_queues

if TYPE_CHECKING:
    from ..._core.transaction import Core


class _Diversion:
    """Its methods replace those of one pipeline for good, so that no late command is lost unnoticed."""

    def __init__(self, core: "Core", resource: str, pipeline: Any) -> None:
        self.core = core
        self.resource = resource
        self.pipeline = pipeline
        self.encode = pipeline.connection_pool.get_encoder().encode

    def install(self) -> None:
        pipeline = self.pipeline
        pipeline.pipeline_execute_command = self.queue
        pipeline.immediate_execute_command = pipeline.watch = self.refuse_watch
        pipeline.execute = self.refuse_execute
        pipeline.multi = lambda: None  # The branch is atomic anyway, and RQ 1 calls this for every job.
        pipeline.pipeline = lambda *_, **__: pipeline

    def make_command(self, words: tuple[Any, ...]) -> Command:
        name, *subcommand = (words[0] if isinstance(words[0], str) else words[0].decode()).split()
        arguments = [bytes(self.encode(word)) for word in (*subcommand, *words[1:])]
        return Command(self.resource, name, arguments, functools.partial(self.run_directly, name, *arguments))

    def queue(self, *words: object, **options: object) -> Any:
        self.core.check_process()
        self.core.outbox.add(self.make_command(words))
        return self.pipeline

    def run_directly(self, *words: object) -> object:
        plain = type(self.pipeline).pipeline(self.pipeline, transaction=False)
        plain.pipeline_execute_command(*words)
        return plain.execute()

    def refuse_execute(self, *_: object, **__: object) -> NoReturn:
        raise UsageError(f"{self.resource}: execute() cannot be used on a pipeline that has been enlisted, "
                         "because only a commit sends its commands. Leave the call out, or use a new pipeline")

    def refuse_watch(self, *_: object, **__: object) -> NoReturn:
        raise UsageError(f"{self.resource}: an enlisted pipeline cannot WATCH, because a prepared branch must "
                         "commit whatever changes. RQ needs that for depends_on; enqueue such a job from the "
                         "one that it depends on")


def _find_diversion(pipeline: object) -> _Diversion | None:
    owner = getattr(getattr(pipeline, "pipeline_execute_command", None), "__self__", None)
    return owner if isinstance(owner, _Diversion) else None


def _find_resource(pipeline: object) -> str | None:
    return diversion.resource if (diversion := _find_diversion(pipeline)) else None


def enlist_pipeline(core: "Core", resource: str, pipeline: Any) -> None:
    """Raises before it changes anything."""
    if inspect.iscoroutinefunction(pipeline.reset) and not core.runtime.is_async:
        raise TypeError(f"{resource}: expected a synchronous pipeline, not one of redis.asyncio. Use "
                        "assent.AsyncClient")
    if (earlier := _find_diversion(pipeline)) and earlier.core.is_open:
        if (earlier.core, earlier.resource) != (core, resource):
            raise UsageError(f"{resource}: the pipeline is enlisted already, for {earlier.resource}")
    diversion = _Diversion(core, resource, pipeline)
    if pipeline.watching:
        diversion.refuse_watch()
    adopted = [diversion.make_command(words) for words, _ in pipeline.command_stack]
    core.outbox.note_database(resource, int(pipeline.connection_pool.connection_kwargs.get("db") or 0))
    guard_queues(_find_resource)
    diversion.install()
    pipeline.command_stack.clear()
    for command in adopted:
        core.outbox.add(command)

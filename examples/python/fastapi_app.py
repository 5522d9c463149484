"""A FastAPI application: live configuration, a job that runs in one process of all hosts, and a
fenced write.

    python3 -m uvicorn fastapi_app:app --workers 3
"""

import asyncio
import contextlib
import json
import logging
import os
from typing import AsyncIterator

from fastapi import FastAPI, Request, Response
from pydantic import BaseModel

import kvd


class Config(BaseModel):
    greeting: str


def parse(document: bytes) -> Config:
    return Config(**json.loads(document))  # since pydantic 2: Config.model_validate_json


async def work(leader: kvd.aio.Leadership) -> None:
    while True:  # canceled when the leadership is lost
        await asyncio.sleep(1)
        await leader.put("/app/last-run", str(os.getpid()))  # fenced


async def schedule(client: kvd.aio.Client) -> None:
    while True:
        try:
            await client.lead("/locks/app/scheduler", str(os.getpid()), work, ttl=10)
        except Exception:  # or else this process would never run the job again
            logging.exception("the job failed")
            await asyncio.sleep(1)


@contextlib.asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with (kvd.aio.Client.from_context() as client,
                client.settings("/app/settings.json", parse, cache="settings.cache") as settings):
        app.state.client, app.state.settings = client, settings
        scheduler = asyncio.create_task(schedule(client))
        yield
        scheduler.cancel()  # a leader resigns, so that its successor need not wait for the TTL
        await asyncio.wait([scheduler])


app = FastAPI()
app.router.lifespan_context = lifespan  # since FastAPI 0.93: FastAPI(lifespan=lifespan)


@app.get("/")
async def greet() -> Response:
    config = app.state.settings.current  # from memory
    return Response(config.greeting, media_type="text/plain",
                    headers={"X-Worker": str(os.getpid())})


@app.put("/")
async def write(request: Request) -> Response:
    response = Response("nothing was written", 409)
    with contextlib.suppress(kvd.LockBusy, kvd.LockLost):
        async with app.state.client.lock("/locks/app/jobs", wait=10, ttl=10) as lock:
            value = await request.body()  # the work, which may take long
            await lock.put("/app/result", value)  # fenced
            response = Response("written")
    return response

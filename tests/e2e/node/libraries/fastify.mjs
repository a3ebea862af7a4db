// Lets ../calls-adapter.mjs import Fastify, which is installed only for this folder.
export { default } from 'fastify';

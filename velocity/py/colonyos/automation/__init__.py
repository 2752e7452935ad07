"""Crons and generators, which start workflows automatically."""
